# From the top of the source tree:
#   docker build -f packaging/container/Dockerfile -t mgrepl .
ARG POSTGRES_TAG=17-bookworm

FROM postgres:${POSTGRES_TAG} AS build
# The headers must be those of the image's server.
# hadolint ignore=DL3008
RUN apt-get update && apt-get install -y --no-install-recommends \
        gcc libarchive-dev libc6-dev libicu-dev libkrb5-dev liblz4-dev libmicrohttpd-dev libpq-dev \
        libsodium-dev libssl-dev libzmq3-dev libzstd-dev zlib1g-dev \
        make "postgresql-server-dev-$PG_MAJOR=$PG_VERSION" \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
# Further compiler options, such as -O0.
ARG COPT=
RUN make clean && make -j"$(nproc)" HTTP=yes && make install DESTDIR=/out

FROM postgres:${POSTGRES_TAG}
# hadolint ignore=DL3008
RUN apt-get update && apt-get install -y --no-install-recommends \
        libarchive13 liblz4-1 libmicrohttpd12 libsodium23 libzmq5 libzstd1 openssl tini zlib1g \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /out/ /
COPY packaging/container/entrypoint /usr/local/bin/mgrepl-entrypoint
# During a join, the keys are beside the data directory, so that is a subdirectory of the volume.
# The volume is /var/lib/postgresql/data up to PostgreSQL 17, and /var/lib/postgresql from 18 on.
ENV PGDATA=/var/lib/postgresql/data/node
EXPOSE 5432 5701 5702 5780
HEALTHCHECK --interval=5s --timeout=3s --start-period=5m CMD ["bash", "-c", \
    "exec 3<>/dev/tcp/127.0.0.1/5780 && printf 'GET /health HTTP/1.0\\r\\n\\r\\n' >&3 && grep -q '^HTTP/1.. 200' <&3"]
ENTRYPOINT ["mgrepl-entrypoint"]
CMD ["postgres"]
