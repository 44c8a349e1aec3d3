"""What an owner measures about its groups' service while their resources run, and its reports of that."""
