# A Linux for the demos, the course and the quick start: see docs/platforms.md. The checkout is mounted, not copied.
FROM mcr.microsoft.com/devcontainers/base:bookworm
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        default-jre-headless jq make procps python3 python3-venv redis-server \
    && rm -rf /var/lib/apt/lists/*
ENV LANG=C.UTF-8
