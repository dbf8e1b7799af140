"""OpenTofu with the pg backend: while one apply runs, the state lock refuses a second one."""
# behind the balancer
# needs conda: opentofu=1.11.5
import os
import pathlib
import subprocess

import balanced as b

ROUNDS = 4

# terraform_data is built in, so no provider is downloaded.  Creating it lasts until the file "go" exists.
pathlib.Path('main.tf').write_text('''
terraform {
  backend "pg" {}
}
variable "round" {}
resource "terraform_data" "resource" {
  triggers_replace = var.round
  provisioner "local-exec" {
    command = "echo created >>created; until [ -e go ]; do sleep 0.05; done"
  }
}
''')
os.environ.update(PG_CONN_STR=f'postgres://{b.USER}@{b.HOST}:{b.PORT}/{b.DATABASE}?sslmode=disable',
                  CHECKPOINT_DISABLE='1', TF_IN_AUTOMATION='1', TF_INPUT='0')
tofu = f'{b.PROGRAMS}/opentofu/bin/tofu'
created, go = pathlib.Path('created'), pathlib.Path('go')


def start_apply(number):
    return subprocess.Popen([tofu, 'apply', '-auto-approve', '-no-color', f'-var=round={number}'],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def outcome(process):
    output = process.communicate()[0]
    if process.returncode == 0:
        return 'success'
    return 'locked' if 'Error acquiring the state lock' in output and 'locked' in output else ' '.join(output.split())[-300:]


def creations():
    return len(created.read_text().split())


b.run(tofu, 'init', '-no-color')
for number in range(ROUNDS):
    created.write_text('')
    go.unlink(missing_ok=True)
    try:
        first = start_apply(number)
        b.wait_for('the first apply', lambda: creations() == 1 or first.poll() is not None)
        second = start_apply(number)
        b.wait_for('the second apply', lambda: creations() == 2 or second.poll() is not None)
    finally:
        go.touch()
    b.expect('first apply', outcome(first), 'success')
    b.expect('concurrent apply', outcome(second), 'locked')
    b.expect('later apply', outcome(start_apply(number)), 'success')
    b.expect('creations of the resource', creations(), 1)
b.finish()
