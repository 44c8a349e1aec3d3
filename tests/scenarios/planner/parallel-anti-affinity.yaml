why: Anti-affinity also applies to instances. A spare that hosts a group of the same class is chosen last.
given:
  nodes: {NODE1: up, NODE2: up, NODE3: up, NODE4: up}
  groups:
    SQL: {owner: NODE3, anti_affinity: [heavy]}
    WEB: {parallel: 2, anti_affinity: [heavy], preferred: [NODE1, NODE2, NODE3, NODE4], at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE1 dies]
plan:
  - assign WEB#1 to NODE4
because:
  - NODE1 went down; NODE4 is the next preferred owner that can take it; NODE2 already has an instance of WEB; NODE3 hosts SQL, which has anti-affinity with WEB
then: {SQL: NODE3, WEB#1: NODE4, WEB#2: NODE2}
