why: Nothing is stopped if that would not make enough room.
nodes: 2
groups:
  PROD: NODE1
  TEST: NODE2
  MAIL: NODE2
set:
  NODE1: {Limits: slots=2}
  NODE2: {Limits: slots=2}
  TEST: {Uses: slots=1, Priority: 1000}
  MAIL: {Uses: slots=1, Priority: 3000}
  PROD: {Uses: slots=2, Priority: 3000}
event: [NODE1 dies]
steps:
- NODE1 dies:
  - stop PROD on NODE1
then:
  PROD: blocked, because NODE1 is down; NODE2 has no slots free, and PROD needs 2
  TEST: NODE2
  MAIL: NODE2
