why: >
  A preferred owner whose replica is not a candidate gets the group by neither failover nor failback. A score of 0 is
  enough.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    COPIES: {parallel: 0, at: [NODE1, NODE2, NODE3], resources: {DB: {agent: Stateful}}}
    MAIN: {owner: NODE3, preferred: [NODE2], failback: true, homecoming: true, resources: {LEAD: {promotes: DB, scores: {NODE1: 0, NODE2: -1, NODE3: 5}}}}
event: [everything settles, NODE3 dies]
plan:
  - assign MAIN to NODE1
  - nobody takes COPIES#3
because:
  - NODE3 went down; NODE1 is the only node that can take it; the replica on NODE2 is not a candidate for LEAD, because its agent has no promotion score (or -1)
  - 'no node can take it: NODE1 already has an instance of COPIES; NODE2 already has an instance of COPIES; NODE3 is down'
then: {MAIN: NODE1, COPIES#1: NODE1, COPIES#2: NODE2, COPIES#3: null}
