why: A stopping host announces that it leaves, so the others do not wait for the detection time.
given:
  hosts: [1, 2]
  rules: [All 80 TCP Multiple Single Equal]
event:
  - host 2 stop
  - 10 ms pass
plan:
  - '0 ms, host 2: Cluster mode stopped on host 2: it is stopped.'
  - '0 ms, host 1: Host 1 is converging (member lost): host 2 left or became unreachable. The previous map stays in use meanwhile.'
  - '0 ms, host 1: Host 1 converged as DEFAULT host alone as part of the cluster.'
then:
  host 1: 'converged as DEFAULT; All 80-80 TCP: 60; the rest: 60'
  host 2: stopped
