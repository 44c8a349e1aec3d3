why: A disabled resource stops without affecting dependent groups, and a start of its group skips it.
nodes: 2
groups:
  APP: NODE2
  DB: {owner: NODE1, resources: {db: , old: }}
set:
  APP: {FirmDependencies: DB}
event: [old gets Enabled 0, DB is started, old gets Enabled 1, DB is started, old is wanted offline]
steps:
- old gets Enabled 0: []
- DB is started: []
- old gets Enabled 1: []
- DB is started: []
- old is wanted offline:
  - stop APP on NODE2, because it depends on DB, whose resource old is set to offline
then:
  APP: blocked, because it depends on DB, whose resource old is set to offline
  DB: NODE1
