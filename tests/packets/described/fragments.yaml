why: >
  Only the first fragment has ports, and later fragments follow it, even without affinity. A fragment that arrives
  before the first is accepted by every host, and reassembly discards it on hosts that do not get the first.
given: {hosts: 2, rules: [All 53 UDP Multiple None]}
then:
  - "198.51.100.7:1001 > 192.0.2.10:53 UDP fragment=0+ id=1": drop bucket-of-another; rule 0, bucket 39 of host 2
  - "198.51.100.7 > 192.0.2.10 UDP fragment=1480+ id=1": drop fragment-of-another
  - "198.51.100.7 > 192.0.2.10 UDP fragment=2960 id=1": drop fragment-of-another
  - "198.51.100.7:1003 > 192.0.2.10:53 UDP fragment=0+ id=2": accept bucket-owner; rule 0, bucket 30 of host 1
  - "198.51.100.7 > 192.0.2.10 UDP fragment=1480 id=2": accept fragment-follows
  - "198.51.100.7 > 192.0.2.10 UDP fragment=1480 id=3": accept fragment-unplaced
  - "198.51.100.8 > 192.0.2.10 UDP fragment=1480 id=1": accept fragment-unplaced
  - "[2001:db8::7]:1000 > [2001:db8::10]:53 UDP fragment=0+ id=9": accept bucket-owner; rule 0, bucket 2 of host 1
  - "2001:db8::7 > 2001:db8::10 UDP fragment=1448 id=9": accept fragment-follows
  - "198.51.100.7:1001 > 192.0.2.10:53 UDP fragment=0+ id=4 cut=40": drop malformed
  - "198.51.100.7 > 192.0.2.10 UDP fragment=1480 id=4": accept fragment-unplaced
  - wait_ms: 30001
  - "198.51.100.7 > 192.0.2.10 UDP fragment=1480 id=2": accept fragment-unplaced
