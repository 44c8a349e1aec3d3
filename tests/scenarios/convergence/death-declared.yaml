why: When the cluster declares a node down, the others take its clients at once; nobody waits for a silence.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal, All 25 TCP Single]
event:
  - host 1 dies
  - the cluster declares 1 down
  - 10 ms pass
plan:
  - '0 ms, host 2: Host 2 is converging (member lost): host 1 left or cannot be heard. Until then everybody goes on as before.'
  - '0 ms, host 3: Host 3 is converging (unknown): another host sees other members. Until then everybody goes on as before.'
  - '5 ms, host 2: Host 2 converged as DEFAULT host with host 3 as part of the cluster.'
  - '5 ms, host 3: Host 3 converged with host 2.'
then:
  host 2: 'converged as DEFAULT; All 25-25 TCP: 60; All 80-80 TCP: 30; the rest: 60'
  host 3: 'converged; All 25-25 TCP: 0; All 80-80 TCP: 30; the rest: 0'
