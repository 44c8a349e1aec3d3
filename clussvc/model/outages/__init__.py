"""Records of periods in which a node or one of its client networks was out of service."""
