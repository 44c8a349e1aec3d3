why: In a partition, the side without cluster quorum takes no traffic.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - hosts 3 are cut off
  - host 3 loses quorum
  - 600 ms pass
plan:
  - '0 ms, host 3: Cluster mode stopped on host 3: the node has no quorum.'
  - '405 ms, host 1: Host 1 is converging (member lost): host 3 left or became unreachable. The previous map stays in use meanwhile.'
  - '405 ms, host 2: Host 2 is converging (member lost): host 3 left or became unreachable. The previous map stays in use meanwhile.'
  - '405 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '410 ms, host 2: Host 2 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 30; the rest: 60'
  host 2: 'converged; All 80-80 TCP: 30; the rest: 0'
  host 3: stopped
