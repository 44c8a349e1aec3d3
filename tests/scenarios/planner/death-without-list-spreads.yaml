why: Without preferred owners, a failed node's groups are spread over the other nodes by a deterministic hash.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up, NODE4: up}
  groups:
    G1: {owner: NODE1}
    G2: {owner: NODE1}
    G3: {owner: NODE1}
    G4: {owner: NODE1}
    G5: {owner: NODE1}
    G6: {owner: NODE1}
    G7: {owner: NODE1}
    G8: {owner: NODE1}
event: [NODE1 dies]
plan:
  - assign G1 to NODE2
  - assign G2 to NODE4
  - assign G3 to NODE3
  - assign G4 to NODE3
  - assign G5 to NODE4
  - assign G6 to NODE2
  - assign G7 to NODE3
  - assign G8 to NODE4
because:
  - NODE1 went down; NODE2 is one of the nodes that can take it
  - NODE1 went down; NODE4 is the least loaded node that can take it
  - NODE1 went down; NODE3 is the least loaded node that can take it
  - NODE1 went down; NODE3 is one of the nodes that can take it
  - NODE1 went down; NODE4 is the least loaded node that can take it
  - NODE1 went down; NODE2 is the least loaded node that can take it
  - NODE1 went down; NODE3 is one of the nodes that can take it
  - NODE1 went down; NODE4 is the least loaded node that can take it
then: {G1: NODE2, G2: NODE4, G3: NODE3, G4: NODE3, G5: NODE4, G6: NODE2, G7: NODE3, G8: NODE4}
