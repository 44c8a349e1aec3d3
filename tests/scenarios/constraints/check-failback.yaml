why: With failback, the address returns once the check has passed for FailbackDelay.
nodes: 2
groups:
  VIP: {owner: NODE1, preferred: [NODE1], failback: true}
  CHECK: {parallel: 0, at: [NODE1, NODE2]}
set:
  VIP: {FirmLocalDependencies: CHECK}
event: [check#1 is down, 1 minutes pass, check#1 recovers, 10 seconds pass]
steps:
- check#1 is down:
  - stop CHECK#1 on NODE1
  - stop VIP on NODE1, because it depends on CHECK, which has failed on NODE1
  - start VIP on NODE2
- 1 minutes pass: []
- check#1 recovers:
  - start CHECK#1 on NODE1
- 10 seconds pass:
  - 'stop VIP on NODE2, because failback: NODE1 can take it again and is preferred to NODE2'
  - start VIP on NODE1
then:
  VIP: NODE1
  CHECK#1: NODE1
  CHECK#2: NODE2
