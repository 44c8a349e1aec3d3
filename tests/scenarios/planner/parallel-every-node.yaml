why: >
  Without a limit, a parallel group runs on every possible owner that is up. One instance waits for the node that is
  down.
given:
  nodes: {NODE1: up, NODE2: down, NODE3: up, NODE4: up}
  groups:
    WEB: {parallel: 0, resources: {SITE: {possible: [NODE1, NODE2, NODE4]}}}
plan:
  - assign WEB#1 to NODE1
  - assign WEB#2 to NODE4
  - nobody takes WEB#3
because:
  - the instance was added; NODE1 is one of the nodes that can take it
  - the instance was added; NODE4 is the only node that can take it; NODE1 already has an instance of WEB; NODE2 is down; NODE3 is not a possible owner of SITE
  - 'no node can take it: NODE1 already has an instance of WEB; NODE2 is down; NODE3 is not a possible owner of SITE; NODE4 already has an instance of WEB'
then: {WEB#1: NODE1, WEB#2: NODE4, WEB#3: null}
