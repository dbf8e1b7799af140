"""Shared by the applications that run behind the balancer, in transparent mode."""
import collections
import concurrent.futures
import contextlib
import json
import os
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request

HOST = '127.0.0.1'
PORT = int(os.environ['APP_PORTS'])
DATABASE = os.environ['APP_DATABASE']
USER = 'app'
FREE_PORT = int(os.environ['APP_FREE_PORT'])
PROGRAMS = os.environ['APP_PROGRAMS']
PATIENCE_S = 60 * float(os.environ.get('MG_PATIENCE') or 3)

_lock = threading.Lock()
_attempts = collections.Counter()
_failures = collections.Counter()


def record(operation, failure=None):
    """Counts one operation, and its failure if there is one."""
    with _lock:
        _attempts[operation] += 1
        if failure:
            _failures[operation, failure] += 1


def expect(what, found, wanted):
    record(what, None if found == wanted else f'found {found}, expected {wanted}')


def finish():
    """Prints the operations and their failures, and exits with status 1 if any failed."""
    for operation, attempts in sorted(_attempts.items()):
        failed = {why: n for (name, why), n in _failures.items() if name == operation}
        print(f'{operation}: {sum(failed.values())} of {attempts} failed')
        for why, n in sorted(failed.items()):
            print(f'    {n} x {why}')
    sys.exit(1 if _failures else 0)


def run(*command, **options):
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **options)
    if done.returncode != 0:
        sys.exit(f'{done.stdout[-3000:]}\n{" ".join(command)}: exit status {done.returncode}')
    return done.stdout


def sql(text, user=USER):
    return run('psql', '-XqAt', '-h', HOST, '-p', str(PORT), '-U', user, '-d', DATABASE, '-c', text).strip()


def wait_for(what, condition):
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f'timed out waiting for {what}')
        time.sleep(0.05)


def at_once(function, arguments):
    """Calls the function with each argument in a thread of its own, and returns the results."""
    with concurrent.futures.ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(function, arguments))


def request(operation, method, path, body=None, headers=None):
    """Sends one request to the web server, without a retry.  Returns its JSON, or None if it failed."""
    message = urllib.request.Request(f'http://{HOST}:{FREE_PORT}{path}', method=method,
                                     data=None if body is None else json.dumps(body).encode(),
                                     headers={'Content-Type': 'application/json', **(headers or {})})
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with without_proxy.open(message, timeout=PATIENCE_S) as response:
            answer = json.loads(response.read() or '{}')
    except urllib.error.HTTPError as error:
        record(operation, f'HTTP {error.code}')
        return None
    record(operation)
    return answer


@contextlib.contextmanager
def web_server(command, ready, **options):
    """Runs a server in the current directory.  It listens on FREE_PORT once its output contains `ready`."""
    def output():
        with open('server.log', errors='replace') as log:
            return log.read()

    def listens():
        if server.poll() is not None:
            sys.exit(f'{output()[-3000:]}\nthe web server has exited')
        return ready in output()

    with open('server.log', 'w') as log:
        server = subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT, **options)
    try:
        wait_for('the web server', listens)
        yield
    finally:
        server.kill()
        server.wait()
