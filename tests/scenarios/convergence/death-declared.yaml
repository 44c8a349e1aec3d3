why: >
  When the cluster declares a node down, the other hosts take over its clients without waiting for the detection time.
given:
  hosts: [1, 2, 3]
  rules: [All 80 TCP Multiple Single Equal, All 25 TCP Single]
event:
  - host 1 dies
  - the cluster declares 1 down
  - 10 ms pass
plan:
  - '0 ms, host 2: Host 2 is converging (member lost): host 1 left or became unreachable. The previous map stays in use meanwhile.'
  - '0 ms, host 3: Host 3 is converging (unknown): another host sees different members. The previous map stays in use meanwhile.'
  - '5 ms, host 2: Host 2 converged as DEFAULT host with host 3 as part of the cluster.'
  - '5 ms, host 3: Host 3 converged with host 2.'
then:
  host 2: 'converged as DEFAULT; All 25-25 TCP: 60; All 80-80 TCP: 30; the rest: 60'
  host 3: 'converged; All 25-25 TCP: 0; All 80-80 TCP: 30; the rest: 0'
