why: A primary does not wait on a node that has no room for its replica.
nodes: 2
groups:
  OTHER: NODE1
  REPLICAS: {parallel: 0, at: [null, NODE2]}
  MAIN: {owner: NODE1, wanted: false, resources: {lead: {promotes: replicas, wanted: false, state: Offline}}}
set:
  OTHER: {StrictAntiAffinity: io}
  REPLICAS: {StrictAntiAffinity: io}
event: [MAIN is started]
steps:
- MAIN is started:
  - start MAIN on NODE2
then:
  OTHER: NODE1
  MAIN: NODE2
  REPLICAS#1: blocked, because NODE2 already has an instance of REPLICAS; NODE1 hosts OTHER, which has strict anti-affinity with REPLICAS#1
  REPLICAS#2: NODE2
