why: A group runs only where its conditions on node attributes hold.
nodes: 2
groups:
  NFS: {owner: NODE1, wanted: false}
set:
  NFS: {NodeConditions: pingd>0}
event: [NFS is started, NODE2 sets pingd to 1000, NODE1 sets pingd to 1000, NODE2 sets pingd to 0, NODE1 sets pingd to 0]
steps:
- NFS is started: []
- NODE2 sets pingd to 1000:
  - start NFS on NODE2
- NODE1 sets pingd to 1000: []
- NODE2 sets pingd to 0:
  - stop NFS on NODE2, because NODE2 does not meet the condition pingd>0 (pingd is 0)
  - start NFS on NODE1
- NODE1 sets pingd to 0:
  - stop NFS on NODE1, because NODE1 does not meet the condition pingd>0 (pingd is 0)
then:
  NFS: blocked, because NODE1 does not meet the condition pingd>0 (pingd is 0); NODE2 does not meet the condition pingd>0 (pingd is 0)
