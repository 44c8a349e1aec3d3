why: A host whose node loses quorum immediately stops taking traffic.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - host 2 loses quorum
  - 10 ms pass
plan:
  - '0 ms, host 2: Cluster mode stopped on host 2: the node has no quorum.'
  - '0 ms, host 1: Host 1 is converging (member lost): host 2 left or became unreachable. The previous map stays in use meanwhile.'
  - '0 ms, host 3: Host 3 is converging (member lost): host 2 left or became unreachable. The previous map stays in use meanwhile.'
  - '5 ms, host 1: Host 1 converged as DEFAULT host with host 3 as part of the cluster.'
  - '10 ms, host 3: Host 3 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 30; the rest: 60'
  host 2: stopped
  host 3: 'converged; All 80-80 TCP: 30; the rest: 0'
