//! Shell commands that run in a bubblewrap sandbox on a checkout of a session's files.
