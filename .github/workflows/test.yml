# Every change: .ci/run, and the compose file, which needs Docker.  Every night, in addition: each
# check of test/schedule.txt, with the next part of each rotating sample.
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
  schedule:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    outputs:
      checks: ${{ steps.read.outputs.checks }}
      day: ${{ steps.read.outputs.day }}
    steps:
      - uses: actions/checkout@v4
      - id: read
        shell: bash
        run: |
          checks=$(perl test/checks/run names | jq -Rcn '[inputs]')
          echo "checks=$checks" >>"$GITHUB_OUTPUT"
          echo "day=$(($(date +%s) / 86400))" >>"$GITHUB_OUTPUT"
  check:
    needs: schedule
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.schedule.outputs.checks) }}
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged
    timeout-minutes: 120
    steps:
      - run: apt-get update && apt-get install -y ca-certificates git make perl
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build earlier releases
      - run: git config --global --add safe.directory '*'
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - run: make check-next CHECKS=${{ matrix.check }} TURN=${{ needs.schedule.outputs.day }} MG_CHECK_MINUTES=110
      - if: failure()
        run: tail -n 300 /var/tmp/mgrepl-roots/checks/*.log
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
