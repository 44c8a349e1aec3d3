why: >
  A host that is stopped, suspended or without quorum accepts nothing for virtual addresses, not even tracked flows. Its
  dedicated address keeps working. Disabling a rule on this host also ends the rule's connections.
given: {hosts: 1, running: true}
then:
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 0, bucket 44 of host 1
  - load: {cut: true}
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": drop rule-disabled-here; rule 0, bucket 44 of host 1
  - load: {}
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 0, bucket 44 of host 1
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": accept known-connection; rule 0, bucket 44 of host 1
  - load: {running: false}
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP ACK": drop stopped
  - "198.51.100.7:1001 > 192.0.2.10:80 TCP SYN": drop stopped
  - "198.51.100.7 > 192.0.2.10 UDP fragment=1480": drop stopped
  - "2001:db8::7 > 2001:db8::10 ICMPv6 icmp=135": drop stopped
  - "198.51.100.7:1000 > 192.0.2.1:22 TCP ACK mac=own": pass dedicated-address
