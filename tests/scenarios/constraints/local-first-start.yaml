why: Groups that were created on different nodes come together when they start.
nodes: 3
groups:
  BACKUP: {owner: NODE2, wanted: false, possible: [NODE2, NODE3]}
  DB: {owner: NODE1, wanted: false}
set:
  BACKUP: {FirmLocalDependencies: DB}
event: [BACKUP is started]
steps:
- BACKUP is started:
  - start DB on NODE3
  - start BACKUP on NODE3
then:
  BACKUP: NODE3
  DB: NODE3
