why: A MaxInstances above the number of possible owners creates no additional instances.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 9, resources: {SITE: {possible: [NODE1, NODE3]}}}
plan:
  - assign WEB#1 to NODE1
  - assign WEB#2 to NODE3
because:
  - the instance was added; NODE1 is one of the nodes that can take it
  - the instance was added; NODE3 is the only node that can take it; NODE1 already has an instance of WEB; NODE2 is not a possible owner of SITE
then: {WEB#1: NODE1, WEB#2: NODE3}
