"""The guard around PySyncObj, which corrects its protocol: elections, leader, follower and snapshot transfer."""
