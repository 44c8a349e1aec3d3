why: A host with different rules is not admitted. The others continue, and still handle the loss of a member.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal, All 25 TCP Single]
  other: [All 80 TCP Multiple Network Equal, All 25 TCP Single]
event:
  - host 3 starts with other rules
  - 600 ms pass
  - host 2 dies
  - 700 ms pass
plan:
  - '0 ms, host 3: Cluster mode started with host id 3.'
  - '500 ms, host 1: Hosts 1 and 3 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
  - '500 ms, host 2: Hosts 2 and 3 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
  - '505 ms, host 3: Hosts 3 and 1 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
  - '505 ms, host 3: Hosts 3 and 2 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
  - '1005 ms, host 1: Host 1 is converging (member lost): host 2 left or became unreachable. The previous map stays in use meanwhile.'
  - '1005 ms, host 1: Host 1 converged as DEFAULT host alone as part of the cluster.'
then:
  host 1: 'converged as DEFAULT; All 25-25 TCP: 60; All 80-80 TCP: 60; the rest: 60'
  host 3: 'converging (Hosts 3 and 1 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule)'
