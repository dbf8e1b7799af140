"""Gitea: its migrations, then four users who open, comment on and close issues of one repository."""
# behind the balancer
# needs conda: gitea=1.25.5
import os

import balanced as b

USERS = [f'user{i}' for i in range(4)]
ROUNDS = 12
ISSUES = '/api/v1/repos/owner/project/issues'

os.environ['PATH'] = f'{b.PROGRAMS}/gitea/bin:{os.environ["PATH"]}'
gitea = ['gitea', '--work-path', os.getcwd(), '--config', os.path.abspath('app.ini')]
with open('app.ini', 'w') as ini:
    ini.write(f'''
[database]
DB_TYPE = postgres
HOST = {b.HOST}:{b.PORT}
NAME = {b.DATABASE}
USER = {b.USER}
DB_RETRIES = 1
[server]
HTTP_ADDR = {b.HOST}
HTTP_PORT = {b.FREE_PORT}
DOMAIN = {b.HOST}
DISABLE_SSH = true
OFFLINE_MODE = true
[security]
INSTALL_LOCK = true
[indexer]
ISSUE_INDEXER_TYPE = db
[cron.update_checker]
ENABLED = false
[mirror]
ENABLED = false
[actions]
ENABLED = false
''')

b.run(*gitea, 'migrate')
b.run(*gitea, 'admin', 'user', 'create', '--admin', '--username', 'owner', '--email', 'owner@example.invalid',
      '--random-password', '--must-change-password=false')
token = b.run(*gitea, 'admin', 'user', 'generate-access-token', '--username', 'owner', '--scopes', 'all', '--raw').split()[-1]


def api(operation, method, path, body=None, user='owner'):
    return b.request(operation, method, path, body, {'Authorization': f'token {token}', 'Sudo': user})


def work(user):
    for i in range(ROUNDS):
        issue = api('open an issue', 'POST', ISSUES, {'title': f'{user} {i}'}, user)
        api('comment on the shared issue', 'POST', f'{ISSUES}/1/comments', {'body': f'{user} {i}'}, user)
        if issue:
            api('comment on an own issue', 'POST', f'{ISSUES}/{issue["number"]}/comments', {'body': 'done'}, user)
            api('close an issue', 'PATCH', f'{ISSUES}/{issue["number"]}', {'state': 'closed'}, user)


with b.web_server([*gitea, 'web'], 'Starting new Web server'):
    for name in USERS:
        api('create a user', 'POST', '/api/v1/admin/users',
            {'username': name, 'email': f'{name}@example.invalid', 'password': token, 'must_change_password': False})
    api('create a repository', 'POST', '/api/v1/user/repos', {'name': 'project'})
    api('open an issue', 'POST', ISSUES, {'title': 'shared'})
    b.at_once(work, USERS)

total = len(USERS) * ROUNDS
b.expect('closed issues', int(b.sql('SELECT count(DISTINCT index) FROM issue WHERE is_closed')), total)
b.expect('comments', int(b.sql('SELECT count(*) FROM comment WHERE type = 0')), 2 * total)
b.finish()
