why: >
  When a partition heals, the side with the weaker claim yields each bucket immediately, and the hosts converge on one
  map.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - hosts 3 are cut off
  - 600 ms pass
  - the segment is whole
  - 200 ms pass
plan:
  - '405 ms, host 1: Host 1 is converging (member lost): host 3 left or became unreachable. The previous map stays in use meanwhile.'
  - '405 ms, host 2: Host 2 is converging (member lost): host 3 left or became unreachable. The previous map stays in use meanwhile.'
  - '405 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '405 ms, host 3: Host 3 is converging (member lost): hosts 1, 2 left or became unreachable. The previous map stays in use meanwhile.'
  - '405 ms, host 3: Host 3 converged as DEFAULT host alone as part of the cluster.'
  - '410 ms, host 2: Host 2 converged with host 1.'
  - '605 ms, host 1: Host 1 is converging (new member): host 3 joined. The previous map stays in use meanwhile.'
  - '605 ms, host 1: Duplicate cluster subnets: host 3 and host 1 have been serving independently; the network may have been partitioned.'
  - '605 ms, host 2: Host 2 is converging (new member): host 3 joined. The previous map stays in use meanwhile.'
  - '605 ms, host 2: Duplicate cluster subnets: host 3 and host 2 have been serving independently; the network may have been partitioned.'
  - '605 ms, host 3: Host 3 is converging (new member): host 1 joined. The previous map stays in use meanwhile.'
  - '605 ms, host 3: Duplicate cluster subnets: host 1 and host 3 have been serving independently; the network may have been partitioned.'
  - '610 ms, host 1: Host 1 converged as DEFAULT host with hosts 2, 3 as part of the cluster.'
  - '615 ms, host 2: Host 2 converged with hosts 1, 3.'
  - '615 ms, host 3: Host 3 converged with hosts 1, 2.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 20, 20 of them dirty; the rest: 60, 60 of them dirty'
  host 2: 'converged; All 80-80 TCP: 20, 20 of them dirty; the rest: 0'
  host 3: 'converged; All 80-80 TCP: 20, 20 of them dirty; the rest: 0'
