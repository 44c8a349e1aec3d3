why: Nothing is displaced while any node has room.
nodes: 3
groups:
  PROD: {owner: NODE1, preferred: [NODE1, NODE2]}
  TEST: NODE2
set:
  NODE1: {Limits: slots=1}
  NODE2: {Limits: slots=1}
  NODE3: {Limits: slots=1}
  PROD: {Uses: slots=1, Priority: 3000}
  TEST: {Uses: slots=1, Priority: 1000}
event: [NODE1 dies]
steps:
- NODE1 dies:
  - stop PROD on NODE1
  - start PROD on NODE3
then:
  PROD: NODE3
  TEST: NODE2
