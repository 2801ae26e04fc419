"""What all suites share: nodes, clusters, stub servers and third-party fixtures."""
