"""Redmine: its migrations, then four users who create issues, notes, and subtasks of one parent."""
# behind the balancer
# The package is only unpacked, because installing it creates a database in the machine's own server.
# needs unpacked: redmine
# needs apt: ruby-actionpack-action-caching ruby-actionpack-xml-parser ruby-addressable ruby-bundler ruby-commonmarker
# needs apt: ruby-csv ruby-html-pipeline ruby-i18n ruby-mail ruby-marcel ruby-mini-magick ruby-mini-mime ruby-mocha
# needs apt: ruby-net-ldap ruby-nokogiri ruby-pg ruby-rails ruby-rbpdf ruby-redcarpet ruby-request-store ruby-roadie-rails
# needs apt: ruby-rotp ruby-rouge ruby-rqrcode ruby-sanitize ruby-task-list ruby-webrick ruby-zip
import json
import os
import secrets
import shutil

import balanced as b

USERS = [f'user{i}' for i in range(4)]
ROUNDS = 6

# The package's links lead to directories of an installed Redmine.
shutil.copytree(f'{b.PROGRAMS}/redmine/usr/share/redmine', 'redmine', symlinks=True)
os.chdir('redmine')
for link in 'Gemfile.lock', 'instances', 'config/database.yml':
    os.remove(link)
for directory in 'config', 'log', 'tmp', 'files', 'public':
    os.makedirs(f'instances/default/{directory}')
database = dict(adapter='postgresql', host=b.HOST, port=b.PORT, database=b.DATABASE, username=b.USER, encoding='utf8')
files = {
    'instances/default/config/database.yml': json.dumps({'production': database}),
    'instances/default/config/secret_key.txt': secrets.token_hex(16),
    'Gemfile.local': 'gem "pg"\ngem "webrick"\n',
    'serve.rb': f'''
require './config/environment'
Redmine::DefaultData::Loader.load('en')
Setting.rest_api_enabled = '1'
Setting.notified_events = []
project = Project.create!(name: 'Project', identifier: 'project')
keys = {USERS}.to_h do |name|
  user = User.create!(login: name, firstname: name, lastname: name, mail: "#{{name}}@example.invalid")
  Member.create!(project: project, user: user, roles: [Role.givable.first])
  [name, user.api_key]
end
File.write('keys.json', keys.to_json)
ActiveRecord::Base.clear_active_connections!
Rack::Handler.get('webrick').run(Rails.application, Host: '{b.HOST}', Port: {b.FREE_PORT}, AccessLog: [])
''',
}
for path, text in files.items():
    with open(path, 'w') as file:
        file.write(text)
os.environ.update(RAILS_ENV='production', SCHEMA='/dev/null', LC_ALL='C.UTF-8')

b.run('/usr/bin/bundle', 'install', '--local', '--quiet')
b.run('/usr/bin/bundle', 'exec', 'rake', 'db:migrate')


def create_issue(operation, user, **fields):
    answer = b.request(operation, 'POST', '/issues.json', {'issue': {'project_id': 'project', 'subject': user, **fields}},
                       {'X-Redmine-API-Key': keys[user]})
    return answer and answer['issue']['id']


def work(user):
    for _ in range(ROUNDS):
        issue = create_issue('create an issue', user)
        create_issue('create a subtask', user, parent_issue_id=parent)
        if issue:
            b.request('add a note', 'PUT', f'/issues/{issue}.json', {'issue': {'notes': 'done'}}, {'X-Redmine-API-Key': keys[user]})


with b.web_server(['/usr/bin/ruby', 'serve.rb'], 'HTTPServer#start'):
    with open('keys.json') as file:
        keys = json.load(file)
    parent = create_issue('create an issue', USERS[0])
    b.at_once(work, USERS)

total = len(USERS) * ROUNDS
b.expect('subtasks', int(b.sql('SELECT count(DISTINCT lft) FROM issues WHERE parent_id IS NOT NULL')), total)
b.expect('subtasks by the nested set of the parent', int(b.sql('SELECT max(rgt - lft) / 2 FROM issues')), total)
b.expect('notes', int(b.sql("SELECT count(*) FROM journals WHERE notes = 'done'")), total)
b.finish()
