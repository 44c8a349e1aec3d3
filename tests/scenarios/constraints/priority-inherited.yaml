why: A provider has the priority of its firm dependents, which keep their room while they wait for it.
nodes: 3
groups:
  DB: NODE1
  APP: NODE2
  MAIL: NODE3
set:
  NODE1: {Limits: slots=1}
  NODE2: {Limits: slots=1}
  NODE3: {Limits: slots=1}
  DB: {Uses: slots=1, Priority: 1000}
  MAIL: {Uses: slots=1}
  APP: {Uses: slots=1, Priority: 3000, FirmDependencies: DB}
event: [NODE1 dies]
steps:
- NODE1 dies:
  - stop DB on NODE1
  - stop APP on NODE2, because it depends on DB, which has lost its node
  - stop MAIL on NODE3, because it is displaced by APP, whose priority 3000 is higher than 2000
  - start DB on NODE2
  - start APP on NODE3
then:
  DB: NODE2
  APP: NODE3
  MAIL: blocked, because NODE1 is down; NODE2 has no slots free, and MAIL needs 1; NODE3 has no slots free, and MAIL needs 1
