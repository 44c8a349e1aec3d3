why: A provider also moves to a node on which its dependent has to displace a lower priority.
nodes: 2
groups: {DB: NODE1, APP: NODE1, LOW: {owner: NODE2, possible: [NODE2]}}
set:
  NODE2: {Limits: slots=1}
  LOW: {Uses: slots=1, Priority: 1000}
  APP: {Uses: slots=1, NodeConditions: ping!=0, FirmLocalDependencies: DB}
event: [NODE1 sets ping to 0]
steps:
- NODE1 sets ping to 0:
  - stop APP on NODE1, because NODE1 does not meet the condition ping!=0 (ping is 0)
  - stop DB on NODE1, because its dependent APP cannot run on NODE1
  - stop LOW on NODE2, because it is displaced by APP, whose priority 2000 is higher than 1000
  - start DB on NODE2
  - start APP on NODE2
then:
  DB: NODE2
  APP: NODE2
  LOW: blocked, because NODE1 is not a possible owner of low; NODE2 has no slots free, and LOW needs 1
