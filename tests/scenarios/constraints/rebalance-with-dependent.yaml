why: A rebalance returns a group to its preferred owner, together with its local dependent.
nodes: 2
groups:
  DB: {owner: NODE2, preferred: [NODE1]}
  BACKUP: NODE2
set:
  BACKUP: {FirmLocalDependencies: DB}
event: [rebalance, rebalance]
steps:
- rebalance:
  - 'stop BACKUP on NODE2, because rebalance: it must run together with DB'
  - 'stop DB on NODE2, because rebalance: it is not on its best available preferred owner'
  - start DB on NODE1
  - start BACKUP on NODE1
- rebalance: []
then:
  DB: NODE1
  BACKUP: NODE1
