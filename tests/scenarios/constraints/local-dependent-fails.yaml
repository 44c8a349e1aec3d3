why: A provider does not move for a dependent that fails.
nodes: 2
groups:
  BACKUP: NODE1
  DB: NODE1
set:
  BACKUP: {FirmLocalDependencies: DB}
event: [[backup is down, backup fails]]
steps:
- backup is down, backup fails:
  - stop BACKUP on NODE1
then:
  BACKUP: down
  DB: NODE1
