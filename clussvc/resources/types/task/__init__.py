"""The schedule, runs, commands and metrics of the type Scheduled Task."""
