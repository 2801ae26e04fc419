"""Small coding tasks for an agent."""
