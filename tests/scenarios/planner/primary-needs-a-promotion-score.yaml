why: >
  A negative or missing promotion score means that the data is stale. The group waits rather than promote that replica.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    COPIES: {parallel: 0, at: [NODE1, NODE2, NODE3], resources: {DB: {agent: Stateful}}}
    MAIN: {owner: NODE1, resources: {LEAD: {promotes: DB, scores: {NODE1: 10, NODE2: -1000000, NODE3: -1}}}}
event: [NODE1 dies]
plan:
  - nobody takes MAIN
  - nobody takes COPIES#1
because:
  - 'no node can take it: NODE1 is down; the replica on NODE2 is not a candidate for LEAD, because its agent has the promotion score -INFINITY; the replica on NODE3 is not a candidate for LEAD, because its agent has no promotion score (or -1); to promote stale data anyway, run: cluster resource promote LEAD NODE'
  - 'no node can take it: NODE1 is down; NODE2 already has an instance of COPIES; NODE3 already has an instance of COPIES'
then: {MAIN: null, COPIES#1: null, COPIES#2: NODE2, COPIES#3: NODE3}
