why: A group waits ten seconds for the check on its own node before it takes another node.
nodes: 2
groups:
  VIP: {owner: NODE1, wanted: false}
  CHECK: {parallel: 0, at: [NODE1, NODE2]}
set:
  VIP: {FirmLocalDependencies: CHECK}
event: [CHECK is wanted offline, [CHECK#1 hangs, VIP is started], 10 seconds pass]
steps:
- CHECK is wanted offline:
  - stop CHECK#1 on NODE1
  - stop CHECK#2 on NODE2
- CHECK#1 hangs, VIP is started:
  - start CHECK#2 on NODE2
- 10 seconds pass:
  - start VIP on NODE2
then:
  VIP: NODE2
  CHECK#1: down
  CHECK#2: NODE2
