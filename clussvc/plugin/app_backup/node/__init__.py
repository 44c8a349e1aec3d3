"""What the jobs do on the group's owner: restic, dumps and directories."""
