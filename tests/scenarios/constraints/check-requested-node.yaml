why: A group that was asked to start on a node waits there, until a start names no node.
nodes: 2
groups:
  VIP: {owner: NODE2, wanted: false}
  CHECK: {parallel: 0, at: [NODE1, NODE2]}
set:
  VIP: {FirmLocalDependencies: CHECK}
event: [check#1 is down, VIP is brought online on NODE1, 1 hours pass, VIP is started]
steps:
- check#1 is down:
  - stop CHECK#1 on NODE1
- VIP is brought online on NODE1: []
- 1 hours pass: []
- VIP is started:
  - start VIP on NODE2
then:
  VIP: NODE2
  CHECK#1: down
  CHECK#2: NODE2
