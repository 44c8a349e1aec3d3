why: With a soft local dependency, the address prefers a passing check but runs without one.
nodes: 2
groups:
  VIP: NODE1
  CHECK: {parallel: 0, at: [NODE1, NODE2]}
set:
  VIP: {SoftLocalDependencies: CHECK}
event: [check#1 is down, check#2 is down, check#1 recovers, VIP moves to NODE2]
steps:
- check#1 is down:
  - stop CHECK#1 on NODE1
  - stop VIP on NODE1, because CHECK is online on NODE2, but not on NODE1
  - start VIP on NODE2
- check#2 is down:
  - stop CHECK#2 on NODE2
- check#1 recovers:
  - start CHECK#1 on NODE1
  - stop VIP on NODE2, because CHECK is online on NODE1, but not on NODE2
  - start VIP on NODE1
- VIP moves to NODE2:
  - stop VIP on NODE1, because ada moved it
  - start VIP on NODE2
then:
  VIP: NODE2
  CHECK#1: NODE1
  CHECK#2: down
