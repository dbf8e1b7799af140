# Every change: all tests on PostgreSQL 15, a subset on 16 to 18 with the major upgrade from 15, the
# main paths on servers with assertions or link-time optimization, and the container.  Every night,
# in addition: all tests on 16 to 18 and with assertions, the suite in optimistic mode, the
# packages, new seeds for the simulator, and the fuzzers.
name: test
on:
  push:
  pull_request:
  schedule:
    - cron: '17 1 * * *'
permissions:
  contents: read
jobs:
  all:
    strategy:
      fail-fast: false
      matrix:
        mode: ${{ fromJSON(github.event_name == 'schedule' && '["transparent", "optimistic"]' || '["transparent"]') }}
    env:
      MG_MODE: ${{ matrix.mode }}
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 90
    steps:
      - run: apt-get update && apt-get install -y git # without it, the checkout has no history
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run
  versions:
    strategy:
      fail-fast: false
      matrix:
        version: [16, 17, 18]
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 120
    steps:
      - run: apt-get update && apt-get install -y ca-certificates git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - run: micromamba --version # without it, test/versions skips the major upgrade
      - run: make test-versions VERSIONS=${{ matrix.version }} TESTS="${{ github.event_name == 'schedule' && 'all long' || 'main 144 145 355 356' }}"
  server-builds:
    strategy:
      fail-fast: false
      matrix:
        build: [asserts, lto]
        version: [15, 18]
    env:
      TARGET: ${{ github.event_name == 'schedule' && matrix.build == 'asserts' && 'test-all' || 'test' }}
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: ${{ github.event_name == 'schedule' && 300 || 60 }}
    steps:
      - run: apt-get update && apt-get install -y ca-certificates git make
      - uses: actions/checkout@v4
        with:
          path: mgrepl # beside the server's source, because the tests copy their whole tree
          fetch-depth: 0 # the upgrade tests build earlier releases
      - uses: actions/checkout@v4
        with:
          repository: postgres/postgres
          ref: REL_${{ matrix.version }}_STABLE # it already has the changes of the next minor release
          path: postgres
          persist-credentials: false
      - run: make test-${{ matrix.build }} SOURCE="$GITHUB_WORKSPACE/postgres" TARGET="$TARGET"
        working-directory: mgrepl
  entrypoint:
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 30
    steps:
      - run: apt-get update && apt-get install -y git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the test also runs the entrypoint of release 1.3
      - run: make test-container
      - run: make test-maintenance test-groups
  image:
    strategy:
      fail-fast: false
      matrix:
        version: [15, 16, 17, 18]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      COMPOSE_FILE: packaging/container/compose.yaml
      POSTGRES_PASSWORD: only-for-this-test
    steps:
      - uses: actions/checkout@v4
      - run: docker compose build --build-arg POSTGRES_TAG=${{ matrix.version }}-bookworm
      - run: docker compose up --wait --wait-timeout 300
      - name: Write through HAProxy
        run: >
          docker compose exec -T -e PGPASSWORD="$POSTGRES_PASSWORD" node2
          psql -h haproxy -p 5000 -U postgres -c 'CREATE TABLE t (id int); INSERT INTO t VALUES (7)' app
      - name: Replace the containers, and keep the volumes
        run: docker compose down && docker compose up --wait --wait-timeout 300
      - name: Read on each node
        run: |
          for node in node1 node2 node3; do
            docker compose exec -T "$node" psql -At -U postgres -c 'TABLE t' app | grep -x 7
          done
      - if: failure()
        run: docker compose logs
  install:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 60
    steps:
      - run: apt-get update && apt-get install -y git make
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: make test-bare test-packages
  night:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    container: debian:12
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: apt-get update && apt-get install -y make && make deps
      - run: make sim SEEDS=20000 FIRST=$((GITHUB_RUN_ID % 100000 * 20000))
      - run: make fuzz
