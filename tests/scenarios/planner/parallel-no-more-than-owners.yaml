why: MaxInstances beyond the number of possible owners changes nothing; there are no instances that could never run.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up}
  groups:
    WEB: {parallel: 9, resources: {SITE: {possible: [NODE1, NODE3]}}}
plan:
  - assign WEB#1 to NODE1
  - assign WEB#2 to NODE3
because:
  - the instance was added; NODE1 is one of the nodes that can take it
  - the instance was added; NODE3 is the only node that can take it; NODE1 has WEB#1 already; NODE2 is no possible owner of SITE#2
then: {WEB#1: NODE1, WEB#2: NODE3}
