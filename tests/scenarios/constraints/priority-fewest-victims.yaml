why: One large group gives way rather than two small ones.
nodes: 2
groups:
  PROD: NODE1
  S1: NODE2
  BIG: NODE2
  S2: NODE2
set:
  NODE1: {Limits: slots=4}
  NODE2: {Limits: slots=4}
  S1: {Uses: slots=1}
  S2: {Uses: slots=1}
  BIG: {Uses: slots=2}
  PROD: {Uses: slots=2, Priority: 3000}
event: [NODE1 dies]
steps:
- NODE1 dies:
  - stop PROD on NODE1
  - stop BIG on NODE2, because it is displaced by PROD, whose priority 3000 is higher than 2000
  - start PROD on NODE2
then:
  PROD: NODE2
  S1: NODE2
  BIG: blocked, because NODE1 is down; NODE2 has no slots free, and BIG needs 2
  S2: NODE2
