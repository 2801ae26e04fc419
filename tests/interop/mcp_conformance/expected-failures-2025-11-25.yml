# What this server does not offer to clients of protocol version 2025-11-25 and older, and why: no
# request needs a session here, so that any node answers any request.
server:
  # These four want the server to send a request of its own (sampling/createMessage, elicitation/create)
  # and to wait for the client's answer. In these versions the answer is a separate POST that only the
  # process holding the session can match. A client of version 2026-07-28 gets the same by input-required
  # results, which the suite tests there.
  - tools-call-sampling
  - tools-call-elicitation
  - elicitation-sep1034-defaults
  - elicitation-sep1330-enums
