why: >
  Frames for the cluster with truncated or inconsistent headers are dropped. A truncated payload is left to the IP
  stack.
given: {hosts: 1}
then:
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN cut=13": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN cut=14": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN cut=33": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN cut=34": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN cut=53": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN cut=54": accept bucket-owner; rule 0, bucket 44 of host 1
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN hex=14:65": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN hex=14:44": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN hex=14:4f": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN hex=16:0013": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN hex=16:0027": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN hex=46:40": drop malformed
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN options=10": accept bucket-owner; rule 0, bucket 44 of host 1
  - "198.51.100.7:1000 > 192.0.2.10:80 TCP SYN options=10 cut=60": drop malformed
  - "198.51.100.7:1000 > 192.0.2.99:80 TCP SYN hex=16:0013": pass other-address
  - "198.51.100.7:1000 > 192.0.2.10:80 UDP cut=41": drop malformed
  - "198.51.100.7 > 192.0.2.10 GRE cut=37": drop malformed
  - "[2001:db8::7]:1000 > [2001:db8::10]:80 TCP SYN headers=0,60,43,60": accept bucket-owner; rule 0, bucket 41 of host 1
  - "[2001:db8::7]:1000 > [2001:db8::10]:80 TCP SYN headers=60,60,60,60,60,60": accept bucket-owner; rule 0, bucket 41 of host 1
  - "[2001:db8::7]:1000 > [2001:db8::10]:80 TCP SYN headers=60,60,60,60,60,60,60": drop too-many-headers
  - "[2001:db8::7]:1000 > [2001:db8::10]:80 TCP SYN headers=60 cut=61": drop malformed
  - "[2001:db8::7]:1000 > [2001:db8::10]:80 TCP SYN headers=60 hex=55:ff": drop malformed
  - "[2001:db8::7]:1000 > [2001:db8::10]:80 TCP SYN cut=53": drop malformed
  - "[2001:db8::7]:1000 > [2001:db8::10]:80 TCP SYN hex=18:0013": drop malformed
