# The image of dts; docs/docker.md shows how to use it. In the root of a checkout:
#   git archive HEAD | docker build -f stage5_ops/deploy/Dockerfile -t dts:local -
# This sends only committed files to Docker, whatever else is in the checkout.
FROM python:3.15-slim AS build
WORKDIR /src
ENV UV_NO_CACHE=1 UV_PYTHON_DOWNLOADS=never
RUN pip install --no-cache-dir "uv>=0.9,<1"
COPY pyproject.toml uv.lock README.md README.zh-CN.md CHANGELOG.md LICENSE ./
# Install the versions in uv.lock, with which dts was tested.
RUN uv export --frozen --no-dev --no-emit-project --quiet --output-file requirements.txt \
        --extra holidays --extra oidc --extra postgres --extra s3 --extra uv \
    && uv venv --seed /opt/dts \
    && uv pip install --python /opt/dts --require-hashes -r requirements.txt
COPY hatch_build.py ./
COPY docs docs
COPY common common
COPY dts_tools dts_tools
COPY dts_client dts_client
COPY dts_start dts_start
COPY dts_simulation dts_simulation
COPY stage1_mvp stage1_mvp
COPY stage2_zk stage2_zk
COPY stage3_kafka stage3_kafka
COPY stage4_api stage4_api
COPY stage5_ops stage5_ops
RUN uv build --wheel --out-dir dist && uv pip install --python /opt/dts --no-deps dist/*.whl \
    && install stage5_ops/deploy/entrypoint.sh /opt/dts/bin/dts-entrypoint

# No `dts launcher install` here: Docker blocks clone3 by default. Where it is allowed, glibc 2.39 or later is used.
FROM python:3.15-slim
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends curl git jq openssh-client \
    && rm -rf /var/lib/apt/lists/*
# Tasks run as this user, too, with the same permissions.
RUN useradd --system --uid 10001 --create-home --home-dir /var/lib/dts --shell /usr/sbin/nologin dts \
    && install -d -o dts -g dts -m 0700 /var/lib/dts-archive
COPY --from=build /opt/dts /opt/dts
# Even the standard library has no bytecode yet, and the user below can't write any. This comes after COPY, because
# podman rounds the times of the files there, which makes their bytecode stale.
RUN python -m compileall -q -j 0 /opt/dts/lib \
    && python -m compileall -q -j 0 -x '/(site-packages|tests?)/' \
        "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
ENV PATH=/opt/dts/bin:$PATH PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 DTS_HOME=/var/lib/dts/home
USER 10001:10001
WORKDIR /var/lib/dts
VOLUME /var/lib/dts
# 7000: RPC of task-managers; 8080: console and API; 9464: metrics and health
EXPOSE 7000 8080 9464
ENTRYPOINT ["/opt/dts/bin/dts-entrypoint"]
CMD ["server"]
