why: When two sides meet again, each bucket is yielded at once by the side whose claim counts less, and one map follows.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - hosts 3 are cut off
  - 600 ms pass
  - the segment is whole
  - 200 ms pass
plan:
  - '405 ms, host 1: Host 1 is converging (member lost): host 3 left or cannot be heard. Until then everybody goes on as before.'
  - '405 ms, host 2: Host 2 is converging (member lost): host 3 left or cannot be heard. Until then everybody goes on as before.'
  - '405 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '405 ms, host 3: Host 3 is converging (member lost): hosts 1, 2 left or cannot be heard. Until then everybody goes on as before.'
  - '405 ms, host 3: Host 3 converged as DEFAULT host alone as part of the cluster.'
  - '410 ms, host 2: Host 2 converged with host 1.'
  - '605 ms, host 1: Host 1 is converging (new member): host 3 joins. Until then everybody goes on as before.'
  - '605 ms, host 1: Duplicate cluster subnets: host 3 and host 1 have balanced without each other; the network may have been partitioned.'
  - '605 ms, host 2: Host 2 is converging (new member): host 3 joins. Until then everybody goes on as before.'
  - '605 ms, host 2: Duplicate cluster subnets: host 3 and host 2 have balanced without each other; the network may have been partitioned.'
  - '605 ms, host 3: Host 3 is converging (new member): host 1 joins. Until then everybody goes on as before.'
  - '605 ms, host 3: Duplicate cluster subnets: host 1 and host 3 have balanced without each other; the network may have been partitioned.'
  - '610 ms, host 1: Host 1 converged as DEFAULT host with hosts 2, 3 as part of the cluster.'
  - '615 ms, host 2: Host 2 converged with hosts 1, 3.'
  - '615 ms, host 3: Host 3 converged with hosts 1, 2.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 20, 20 of them dirty; the rest: 60, 60 of them dirty'
  host 2: 'converged; All 80-80 TCP: 20, 20 of them dirty; the rest: 0'
  host 3: 'converged; All 80-80 TCP: 20, 20 of them dirty; the rest: 0'
