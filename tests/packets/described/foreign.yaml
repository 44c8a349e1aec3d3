why: Frames that are not for a virtual address pass as if there were no filter, whatever their MAC address.
given: {hosts: 2}
then:
  - "ethernet ffffffffffff0200000000c10806000108000604": pass not-ip
  - "ethernet ffffffffffff0200000000c1886fbf01dec0": pass not-ip
  - "ethernet 02bfc000020a0200000000c18100000108004500": pass not-ip
  - "198.51.100.7:40000 > 192.0.2.99:80 TCP SYN": pass other-address
  - "198.51.100.7:40000 > 192.0.2.99:80 TCP SYN mac=own": pass other-address
  - "198.51.100.7:40000 > 192.0.2.1:80 TCP SYN mac=own": pass dedicated-address
  - "198.51.100.7 > 224.0.0.18 ICMP icmp=8": pass other-address
  - "198.51.100.7:68 > 255.255.255.255:67 UDP mac=all": pass other-address
  - "[2001:db8::7]:40000 > [2001:db8::99]:80 TCP SYN": pass other-address
  - "2001:db8::7 > ff02::1:ff00:10 ICMPv6 icmp=135 mac=all": pass other-address
  - "198.51.100.7:40000 > 192.0.2.10:80 TCP SYN mac=own": accept bucket-owner; rule 0, bucket 44 of host 1
