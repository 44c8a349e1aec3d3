why: A drain or a move to a named node displaces a lower priority, as a failover would.
nodes: 2
groups:
  PROD: NODE1
  TEST: NODE2
set:
  NODE1: {Limits: slots=1}
  NODE2: {Limits: slots=1}
  PROD: {Uses: slots=1}
  TEST: {Uses: slots=1, Priority: 1000}
event: [NODE1 is drained, NODE1 is resumed, PROD moves to NODE2]
steps:
- NODE1 is drained:
  - stop PROD on NODE1, because NODE1 is being drained for maintenance
  - stop TEST on NODE2, because it is displaced by PROD, whose priority 2000 is higher than 1000
  - start PROD on NODE2
- NODE1 is resumed:
  - stop PROD on NODE2, because NODE1 owned it before the drain and has been resumed
  - start PROD on NODE1
  - start TEST on NODE2
- PROD moves to NODE2:
  - stop PROD on NODE1, because ada moved it
  - stop TEST on NODE2, because it is displaced by PROD, whose priority 2000 is higher than 1000
  - start PROD on NODE2
  - start TEST on NODE1
then:
  PROD: NODE2
  TEST: NODE1
