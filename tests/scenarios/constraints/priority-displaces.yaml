why: A higher priority displaces the lowest one, and starts only after that has stopped.
nodes: 3
groups:
  PROD: NODE1
  REPORTS: NODE2
  TEST: NODE3
set:
  NODE1: {Limits: slots=1}
  NODE2: {Limits: slots=1}
  NODE3: {Limits: slots=1}
  PROD: {Uses: slots=1, Priority: 3000}
  REPORTS: {Uses: slots=1}
  TEST: {Uses: slots=1, Priority: 1000}
event: [[TEST hangs, NODE1 dies], TEST continues, NODE1 returns]
steps:
- TEST hangs, NODE1 dies:
  - stop PROD on NODE1
- TEST continues:
  - stop TEST on NODE3, because it is displaced by PROD, whose priority 3000 is higher than 1000
  - start PROD on NODE3
- NODE1 returns:
  - start TEST on NODE1
then:
  PROD: NODE3
  REPORTS: NODE2
  TEST: NODE1
