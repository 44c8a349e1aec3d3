why: >
  Without affinity, the ports of one client fall into different buckets. With single affinity they share one bucket.
  With network affinity so does the client's whole network (24 bits of an IPv4 address, 64 of an IPv6 address).
given: {hosts: 2, rules: [All 80 TCP Multiple None, All 81 TCP Multiple Single, All 82 TCP Multiple Network]}
then:
  - "198.51.100.7:40000 > 192.0.2.10:80 TCP SYN": drop bucket-of-another; rule 0, bucket 41 of host 2
  - "198.51.100.7:40001 > 192.0.2.10:80 TCP SYN": accept bucket-owner; rule 0, bucket 22 of host 1
  - "198.51.100.7:40000 > 192.0.2.10:81 TCP SYN": accept bucket-owner; rule 1, bucket 44 of host 1
  - "198.51.100.7:40001 > 192.0.2.10:81 TCP SYN": accept bucket-owner; rule 1, bucket 44 of host 1
  - "198.51.100.8:40001 > 192.0.2.10:81 TCP SYN": drop bucket-of-another; rule 1, bucket 17 of host 2
  - "198.51.100.7:40000 > 192.0.2.10:82 TCP SYN": drop bucket-of-another; rule 2, bucket 55 of host 2
  - "198.51.100.8:40001 > 192.0.2.10:82 TCP SYN": drop bucket-of-another; rule 2, bucket 55 of host 2
  - "198.51.101.8:40001 > 192.0.2.10:82 TCP SYN": drop bucket-of-another; rule 2, bucket 1 of host 2
  - "[2001:db8:1::7]:40000 > [2001:db8::10]:80 TCP SYN": drop bucket-of-another; rule 0, bucket 51 of host 2
  - "[2001:db8:1::7]:40001 > [2001:db8::10]:80 TCP SYN": accept bucket-owner; rule 0, bucket 32 of host 1
  - "[2001:db8:1::7]:40000 > [2001:db8::10]:81 TCP SYN": drop bucket-of-another; rule 1, bucket 23 of host 2
  - "[2001:db8:1::7]:40001 > [2001:db8::10]:81 TCP SYN": drop bucket-of-another; rule 1, bucket 23 of host 2
  - "[2001:db8:1::7]:40000 > [2001:db8::10]:82 TCP SYN": accept bucket-owner; rule 2, bucket 50 of host 1
  - "[2001:db8:1::8]:40000 > [2001:db8::10]:82 TCP SYN": accept bucket-owner; rule 2, bucket 50 of host 1
  - "[2001:db8:1:1::8]:40000 > [2001:db8::10]:82 TCP SYN": accept bucket-owner; rule 2, bucket 28 of host 1
