why: A local dependent follows its provider through moves and drains.
nodes: 3
groups:
  BACKUP: NODE1
  DB: NODE1
set:
  BACKUP: {FirmLocalDependencies: DB}
event: [DB moves to NODE2, NODE2 is drained, NODE2 is resumed, DB moves, NODE1 is being stopped]
steps:
- DB moves to NODE2:
  - stop BACKUP on NODE1, because it depends on DB, which is moving
  - stop DB on NODE1, because ada moved it
  - start DB on NODE2
  - start BACKUP on NODE2
- NODE2 is drained:
  - stop BACKUP on NODE2, because NODE2 is being drained for maintenance
  - stop DB on NODE2, because NODE2 is being drained for maintenance
  - start DB on NODE3
  - start BACKUP on NODE3
- NODE2 is resumed:
  - stop BACKUP on NODE3, because NODE2 owned it before the drain and has been resumed
  - stop DB on NODE3, because NODE2 owned it before the drain and has been resumed
  - start DB on NODE2
  - start BACKUP on NODE2
- DB moves:
  - stop BACKUP on NODE2, because it depends on DB, which is moving
  - stop DB on NODE2, because ada moved it
  - start DB on NODE1
  - start BACKUP on NODE1
- NODE1 is being stopped:
  - stop BACKUP on NODE1, because NODE1 is being stopped
  - stop DB on NODE1, because NODE1 is being stopped
  - start DB on NODE2
  - start BACKUP on NODE2
then:
  BACKUP: NODE2
  DB: NODE2
