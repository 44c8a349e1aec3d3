why: The possible owners of a Leadership are those of its replicas, even while everything is offline.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    COPIES: {parallel: 0, wanted: false, resources: {DB: {agent: Stateful, wanted: false, possible: [NODE1, NODE2]}}}
    MAIN: {preferred: [NODE3, NODE2], wanted: false, resources: {LEAD: {promotes: DB, wanted: false}}}
plan:
  - assign MAIN to NODE2
  - assign COPIES#1 to NODE1
  - assign COPIES#2 to NODE2
because:
  - the group was created; NODE2 is the first preferred owner that can take it; NODE3 is not a possible owner of DB, which LEAD promotes
  - the instance was added; NODE1 is one of the nodes that can take it
  - the instance was added; NODE2 is the only node that can take it; NODE1 already has an instance of COPIES; NODE3 is not a possible owner of DB
then: {MAIN: NODE2, COPIES#1: NODE1, COPIES#2: NODE2}
