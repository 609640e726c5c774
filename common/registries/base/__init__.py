"""What all registries share: the threads that renew registrations, watch groups and run elections."""
