why: If a host never gets the new rules, all keep the previous ones, and the hosts that differ are reported.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal]
  other: [All 80-90 TCP Multiple Single Equal]
event:
  - host 1 learns the other rules
  - 600 ms pass
plan:
  - '0 ms, host 1: The parameters of host 1 were reloaded.'
  - '0 ms, host 1: Host 1 is converging (modified rules): the rules or parameters have changed. The previous map stays in use meanwhile.'
  - '0 ms, host 2: Host 2 is converging (bad configuration): the configuration of host 1 conflicts with that of the others. The previous map stays in use meanwhile.'
  - '500 ms, host 1: Hosts 1 and 2 differ in port rule ''All 80-90 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
  - '500 ms, host 2: Hosts 2 and 1 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule.'
then:
  host 1: 'converging (Hosts 1 and 2 differ in port rule ''All 80-90 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule); All 80-80 TCP: 30; the rest: 60'
  host 2: 'converging (Hosts 2 and 1 differ in port rule ''All 80-80 TCP'': in its address, ports, protocol, mode, affinity or timeout; give both the same rule); All 80-80 TCP: 30, 30 of them dirty; the rest: 0'
