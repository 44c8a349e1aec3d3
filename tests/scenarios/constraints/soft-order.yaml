why: A soft dependency orders starts and stops that happen together, and nothing else.
nodes: 2
groups:
  APP: {owner: NODE2, wanted: false}
  DB: {owner: NODE1, wanted: false}
set:
  APP: {SoftDependencies: DB}
event: [[APP is started, DB is started], [DB is wanted offline, APP is wanted offline], APP is started, DB is started, db is down]
steps:
- APP is started, DB is started:
  - start DB on NODE1
  - start APP on NODE2
- DB is wanted offline, APP is wanted offline:
  - stop APP on NODE2
  - stop DB on NODE1
- APP is started:
  - start APP on NODE2
- DB is started:
  - start DB on NODE1
- db is down:
  - stop DB on NODE1
then:
  APP: NODE2
  DB: down
