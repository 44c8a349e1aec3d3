why: Each instance depends only on the instance on its own node.
nodes: 2
groups:
  API: {parallel: 0, at: [NODE2, NODE1]}
  CHECK: {parallel: 0, at: [NODE1, NODE2]}
set:
  API: {FirmLocalDependencies: CHECK}
event: [check#1 is down, check#1 recovers]
steps:
- check#1 is down:
  - stop CHECK#1 on NODE1
  - stop API#2 on NODE1, because it depends on CHECK, which has failed on NODE1
- check#1 recovers:
  - start CHECK#1 on NODE1
  - start API#2 on NODE1
then:
  API#1: NODE2
  API#2: NODE1
  CHECK#1: NODE1
  CHECK#2: NODE2
