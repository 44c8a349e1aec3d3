why: >
  With FilterICMP off, every host accepts ICMP. With it on, echo requests are balanced by client address under the first
  Multiple rule, and an error follows the connection that it quotes. Every host accepts neighbour discovery.
given: {hosts: 2, host: 2, filter_icmp: true, rules: [All 25 TCP Single, All 80 TCP Multiple None]}
then:
  - "198.51.100.7 > 192.0.2.10 ICMP icmp=8": drop bucket-of-another; rule 1, bucket 44 of host 1
  - "198.51.100.11 > 192.0.2.10 ICMP icmp=8": accept bucket-owner; rule 1, bucket 25 of host 2
  - "203.0.113.1 > 192.0.2.10 ICMP quote=198.51.100.7/40000": accept bucket-owner; rule 1, bucket 41 of host 2
  - "203.0.113.1 > 192.0.2.10 ICMP quote=198.51.100.7/40001": drop bucket-of-another; rule 1, bucket 22 of host 1
  - "203.0.113.1 > 192.0.2.10 ICMP icmp=3": drop bucket-of-another; rule 1, bucket 44 of host 1
  - "2001:db8::7 > 2001:db8::10 ICMPv6 icmp=128": accept bucket-owner; rule 1, bucket 41 of host 2
  - "2001:db8::7 > 2001:db8::10 ICMPv6 icmp=135": accept neighbour-discovery
  - "2001:db8::7 > 2001:db8::10 ICMPv6 icmp=2 quote=2001:db8::9/40002": accept bucket-owner; rule 1, bucket 35 of host 2
  - "198.51.100.7 > 192.0.2.10 ICMP icmp=8 cut=40": drop malformed
  - load: {filter_icmp: false}
  - "198.51.100.7 > 192.0.2.10 ICMP icmp=8": accept icmp-everywhere
  - "2001:db8::7 > 2001:db8::10 ICMPv6 icmp=128": accept icmp-everywhere
  - load: {running: false}
  - "198.51.100.7 > 192.0.2.10 ICMP icmp=8": drop stopped
