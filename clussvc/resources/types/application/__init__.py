"""Types that run a program: Generic Application and Scheduled Task."""
