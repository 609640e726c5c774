# A Linux for the demos and the course: see docs/install.md. The checkout is mounted, not copied.
FROM mcr.microsoft.com/devcontainers/base:bookworm
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        default-jre-headless jq make procps redis-server \
    && rm -rf /var/lib/apt/lists/*
# uv downloads the Python that .python-version names.
COPY --from=ghcr.io/astral-sh/uv:latest /uv /usr/local/bin/
ENV LANG=C.UTF-8
