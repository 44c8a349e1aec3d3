why: A provider prefers a node on which its local dependent can run, but never stays down for it.
nodes: 3
groups:
  BACKUP: {owner: NODE1, possible: [NODE1, NODE3]}
  DB: {owner: NODE1, preferred: [NODE1, NODE2, NODE3]}
set:
  BACKUP: {FirmLocalDependencies: DB}
event: [NODE1 dies, NODE3 dies]
steps:
- NODE1 dies:
  - stop BACKUP on NODE1
  - stop DB on NODE1
  - start DB on NODE3
  - start BACKUP on NODE3
- NODE3 dies:
  - stop BACKUP on NODE3
  - stop DB on NODE3
  - start DB on NODE2
then:
  BACKUP: down
  DB: NODE2
