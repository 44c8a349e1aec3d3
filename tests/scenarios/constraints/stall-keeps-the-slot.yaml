why: A group that resumes after a stall keeps its room, although another one of equal priority is waiting for it.
nodes: 1
groups:
  A: {owner: NODE1, wanted: false}
  B: NODE1
set:
  NODE1: {Limits: slots=1}
  A: {Uses: slots=1}
  B: {Uses: slots=1}
event: [A is started, NODE1 rejoins, NODE1 rejoins]
steps:
- A is started: []
- NODE1 rejoins:
  - stop B on NODE1
  - start B on NODE1
- NODE1 rejoins:
  - stop B on NODE1
  - start B on NODE1
then:
  A: blocked, because NODE1 has no slots free, and A needs 1
  B: NODE1
