why: >
  A parallel group is placed on its preferred owners in order, one instance per node, and the remaining node is a spare.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 2, preferred: [NODE2, NODE3, NODE1], resources: {SITE: {}}}
plan:
  - assign WEB#1 to NODE2
  - assign WEB#2 to NODE3
because:
  - the instance was added; NODE2 is the first preferred owner that can take it
  - the instance was added; NODE3 is the first preferred owner that can take it; NODE2 already has an instance of WEB
then: {WEB#1: NODE2, WEB#2: NODE3}
