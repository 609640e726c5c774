# An image with all roles of stage 5 and the command `dts`. In the root of a checkout:
#   git archive HEAD | docker build -f stage5_ops/deploy/Dockerfile -t dts:local -
# This sends only committed files to Docker, whatever else is in the checkout.
FROM python:3.12-slim AS build
WORKDIR /src
RUN pip install --no-cache-dir "uv>=0.9,<1"
COPY pyproject.toml uv.lock README.md README.zh-CN.md CHANGELOG.md LICENSE ./
# Install the versions in uv.lock, with which dts was tested.
RUN uv export --frozen --no-dev --no-emit-project --extra oidc --extra postgres --extra s3 --extra uv \
        --output-file requirements.txt \
    && python -m venv /opt/dts \
    && /opt/dts/bin/pip install --no-cache-dir --require-hashes -r requirements.txt
COPY hatch_build.py ./
COPY docs docs
COPY common common
COPY dts_tools dts_tools
COPY dts_client dts_client
COPY dts_start dts_start
COPY simulation simulation
COPY stage1_mvp stage1_mvp
COPY stage2_zk stage2_zk
COPY stage3_kafka stage3_kafka
COPY stage4_api stage4_api
COPY stage5_ops stage5_ops
RUN uv build --wheel --out-dir dist && /opt/dts/bin/pip install --no-cache-dir --no-deps dist/*.whl

# No `dts launcher install` here: Docker blocks clone3 by default. Where it is allowed, glibc 2.39 or later is used.
FROM python:3.12-slim
# Tasks run as this user, too, with the same permissions.
RUN useradd --system --uid 10001 --create-home --home-dir /var/lib/dts --shell /usr/sbin/nologin dts \
    && install -d -o dts -g dts -m 0700 /var/lib/dts-archive
COPY --from=build /opt/dts /opt/dts
ENV PATH=/opt/dts/bin:$PATH PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 DTS_HOME=/var/lib/dts/home DTS_LOG_FORMAT=json
USER 10001:10001
WORKDIR /var/lib/dts
VOLUME /var/lib/dts
# 7000: RPC of task-managers; 8080: API; 9464: metrics and health
EXPOSE 7000 8080 9464
ENTRYPOINT ["python", "-m", "stage5_ops"]
CMD ["--help"]
