FROM debian:bookworm-slim
RUN apt-get update \
 && apt-get install -y --no-install-recommends python3-pip python3-venv systemd \
 && rm -rf /var/lib/apt/lists/*
COPY wheels /wheels
RUN pip install --break-system-packages --no-index --find-links /wheels pipx uv
ENV PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels
