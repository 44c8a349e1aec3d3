"""The stable entry point of the NLB host process. The implementation is in :mod:`clussvc.nlb.host`."""
