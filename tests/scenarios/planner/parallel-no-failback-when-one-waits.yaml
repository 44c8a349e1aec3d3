why: A node that rejoins takes the unowned instance, and no other instance fails back to it.
given:
  nodes: {NODE1: up, NODE2: up}
  groups:
    WEB: {parallel: 2, failback: true, preferred: [NODE1, NODE2], at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE1 dies, everything settles, NODE1 returns]
plan:
  - assign WEB#1 to NODE1
because:
  - NODE1 was also its previous owner
then: {WEB#1: NODE1, WEB#2: NODE2}
