# The formats of invitation tokens, their protocol, and the encryption of stored verifiers.

use strict;
use warnings;

use Digest::SHA qw(hmac_sha256 sha256);
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $dir = PostgreSQL::Test::Utils::tempdir;
my $peers = join '',
  map { MgCluster::tool('', 'keygen', "--name=n$_", "$dir/n$_.key")->{out} } 1, 2;
append_to_file("$dir/peers", $peers);
my $c = MgCluster->new(nodes => 2, keys => 0, main => 'postgres', calm => 1,
	conf => "listen_addresses = '127.0.0.1'\nmgrepl.peers_file = '$dir/peers'\n",
	node_conf => { map { $_ => "mgrepl.key_file = '$dir/n$_.key'\n" } 1, 2 },
	setup => 'CREATE ROLE reader LOGIN');

sub invite
{
	my ($i, $name) = @_;
	my $token = $c->sql($i, "SELECT mgrepl.invite('$name', arbitrator => true)");
	$c->settle;
	return $token;
}

# Use the token on node $i.  Returns 'admitted' or the error.
sub redeem
{
	my ($i, $token, $name) = @_;
	my $r = MgCluster::tool($token, 'keygen', '--token=-', '-U', 'reader', '-h', '127.0.0.1',
		'-p', $c->node($i)->port, "$dir/$name.key");
	$c->settle;
	return $r->{exit} == 0 && $r->{out} =~ /arbitrator $name$/m ? 'admitted' : $r->{err};
}

my $older = invite(1, 'replaced');
my %new = map { $_ => invite(1, $_) } qw(replaced quoted sealed);
like(redeem(1, $older, 'replaced'), qr/invitation token is not valid/,
	'a token replaces an older one for the same name');
is(redeem(2, $new{replaced}, 'replaced'), 'admitted', 'any member accepts a token');
like(redeem(1, $new{quoted} =~ s/^mgrepl2/mgrepl$_/r, 'quoted'), qr/does not contain a valid token/,
	"format $_ is rejected") for 1, 4;
is(redeem(1, "\xEF\xBB\xBF \"" . ucfirst($new{quoted}) . "\"\r\n", 'quoted'), 'admitted',
	'quotes, white space and the case of the prefix are ignored');

# ---- the protocol, computed independently ----
my $secret = pack 'H*', substr($new{sealed}, length 'mgrepl2:', 64);
my $client_key = hmac_sha256("client key\0", $secret);
my $server_key = hmac_sha256("server key\0", $secret);
my $key = sha256('a public key');
my $proof = $client_key ^ hmac_sha256("proof\0$key", sha256($client_key));
my $accept = sprintf q{SELECT encode(answer, 'hex'), encode(seal, 'hex')
	FROM mgrepl.accept_invitation('\x%s', '\x%s', '\x%s')},
  map { unpack 'H*', $_ } hmac_sha256("invitation\0", $secret), $key, $proof;
my ($answer, $seal) = map { pack 'H*', $_ } split /\|/, $c->sql(1, $accept);
ok($seal eq hmac_sha256("answer\0$answer", hmac_sha256("seal\0$key", $server_key)),
	'proof and seal are HMACs');

my ($dump, $errors) = run_command([ 'pg_dump', $c->node(1)->connstr('postgres') . ' user=reader' ]);
ok($errors eq '' && $dump =~ /\tsealed\t/, 'an ordinary role can dump the list') or diag($errors);
my @secrets = ($secret, sha256($secret), $client_key, sha256($client_key), $server_key);
is(scalar(grep { index($dump, unpack 'H*', $_) >= 0 } @secrets), 0, '... which has no verifier');
is($c->try(1, q{SET ROLE reader; SELECT mgrepl.invitation_seal('', '', '', '')})->{sqlstate},
	'42501', '... and cannot have one decrypted');

my %links = ('linked.key' => 'PG_VERSION', 'linked.d' => '.');
symlink($links{$_}, $c->node(1)->data_dir . "/$_") or die $! for keys %links;
is($c->sql(1, q{SELECT name FROM mgrepl.transfer_files() WHERE name ~ '^(linked|pg_hba)'}),
	'pg_hba.conf', 'a joiner gets no file through a symbolic link, as in a base backup');

# Keep only the copy of the verifier that is encrypted for node 1.
$c->sql(1, q{UPDATE mgrepl_admission.nodes SET verifier = substr(verifier, 1, 113)
	WHERE name = 'sealed'});
$c->settle;
$c->refuses(2, $accept, '55000', qr/older than its node key/, 'decryption requires a node key');

is($c->sql($_, q{SELECT count(*) FROM mgrepl.keys WHERE kind = 'node'}), 2, "node $_ has its keys")
  for $c->all;
$c->same_content('after the invitations');

done_testing();
