why: A host that was not admitted joins as soon as its rules match.
given:
  hosts: [1]
  rules: [All 80 TCP Multiple Single Equal]
  other: [All 80 TCP Multiple Network Equal]
event:
  - host 2 starts with other rules
  - 600 ms pass
  - host 1 learns the other rules
  - 50 ms pass
plan:
  - '0 ms, host 2: Cluster mode started with host id 2.'
  - '500 ms, host 1: Hosts 1 and 2 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
  - '600 ms, host 2: Hosts 2 and 1 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
  - '600 ms, host 1: The parameters of host 1 were reloaded.'
  - '600 ms, host 1: Host 1 is converging (modified rules): the rules or parameters have changed. The previous map stays in use meanwhile.'
  - '605 ms, host 1: Host 1 converged as DEFAULT host with host 2 as part of the cluster.'
  - '610 ms, host 2: Host 2 converged with host 1.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 30; the rest: 60'
  host 2: 'converged; All 80-80 TCP: 30, 30 of them dirty; the rest: 0'
