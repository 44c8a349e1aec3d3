why: Only the instance on the least preferred node fails back to a node that rejoins.
given:
  nodes: {NODE1: up, NODE2: up, SPARE: up}
  groups:
    WEB: {parallel: 2, failback: true, preferred: [NODE1, NODE2, SPARE], at: [NODE1, NODE2], resources: {SITE: {}}}
event: [NODE1 dies, everything settles, NODE1 returns]
plan:
  - move WEB#1 SPARE -> NODE1 (failback)
because:
  - 'failback: a node that it prefers to SPARE has become available; NODE1 is the best one that can take it'
then: {WEB#1: NODE1, WEB#2: NODE2}
