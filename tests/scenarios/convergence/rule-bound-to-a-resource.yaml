why: If a rule's resource is not online on a host, only that rule is drained there.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal resource=WEB, All 25 TCP Single]
event:
  - resource WEB is online on 1 2
  - 50 ms pass
  - resource WEB is online on 2
  - 50 ms pass
plan:
  - '50 ms, host 1: Host 1 is converging (modified parameters): the weights of this host have changed. The previous map stays in use meanwhile.'
  - '50 ms, host 2: Host 2 is converging (modified parameters): the weights of host 1 have changed. The previous map stays in use meanwhile.'
  - '50 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '55 ms, host 2: Host 2 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 25-25 TCP: 60; All 80-80 TCP: 0; the rest: 60'
  host 2: 'converged; All 25-25 TCP: 0; All 80-80 TCP: 60, 30 of them dirty; the rest: 0'
