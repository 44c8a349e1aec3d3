why: A script's promotion score only ranks the replicas, so a script may return its lag as a negative number.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    COPIES: {parallel: 0, at: [NODE1, NODE2, NODE3], resources: {DB: {}}}
    MAIN: {owner: NODE1, resources: {LEAD: {promotes: DB, scores: {NODE1: 0, NODE2: -900, NODE3: -20}}}}
event: [NODE1 dies]
plan:
  - assign MAIN to NODE3
  - nobody takes COPIES#1
because:
  - NODE1 went down; NODE3 is the only node that can take it; the replica on NODE2 has a lower promotion score than another
  - 'no node can take it: NODE1 is down; NODE2 already has an instance of COPIES; NODE3 already has an instance of COPIES'
then: {MAIN: NODE3, COPIES#1: null, COPIES#2: NODE2, COPIES#3: NODE3}
