"""The operator: routine maintenance under load, and the checks that it loses and repeats nothing."""
