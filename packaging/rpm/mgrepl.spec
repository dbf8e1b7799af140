# Packages for the PostgreSQL of the PGDG repository; see docs/start/install.md.
#   rpmbuild -tb --define 'pgmajorversion 17' mgrepl-VERSION.tar.gz

%global sname mgrepl
%{!?pgmajorversion:%global pgmajorversion 18}
%{!?pginstdir:%global pginstdir /usr/pgsql-%{pgmajorversion}}

# The headers of a minor release can refer to functions that earlier ones lack.
%global pgversion %((%{pginstdir}/bin/pg_config --version 2>/dev/null || echo %{pgmajorversion}) | grep -oE '[0-9.]+' | head -n 1)

# mgrepl is not tested with link-time optimization of its own code.
%global _lto_cflags %{nil}

# Without "rpath=", PGDG's PGXS adds a run path, which Fedora's check-rpaths rejects.
%global settings PG_CONFIG=%{pginstdir}/bin/pg_config HTTP=yes LINKDIR= rpath= CFLAGS="%{optflags}" LDFLAGS="%{?build_ldflags}"
%global completion bash-completion/completions/mgreplctl

Name:           %{sname}_%{pgmajorversion}
Version:        2.0
Release:        1%{?dist}
Summary:        Synchronous multi-master replication for PostgreSQL %{pgmajorversion}
License:        PostgreSQL
Source0:        %{sname}-%{version}.tar.gz

BuildRequires:  gcc
BuildRequires:  krb5-devel
BuildRequires:  libarchive-devel
BuildRequires:  libicu-devel
BuildRequires:  libmicrohttpd-devel
BuildRequires:  libsodium-devel
BuildRequires:  libzstd-devel
BuildRequires:  lz4-devel
BuildRequires:  make
BuildRequires:  openssl-devel
BuildRequires:  postgresql%{pgmajorversion}-devel
BuildRequires:  systemd-rpm-macros
BuildRequires:  zeromq-devel
BuildRequires:  zlib-devel
# mgreplctl creates certificates with this program.
Requires:       openssl
Requires:       postgresql%{pgmajorversion}-server >= %{pgversion}
Requires(post): %{_sbindir}/update-alternatives
Requires(postun): %{_sbindir}/update-alternatives
# For postgres_fdw, which node groups use.
Recommends:     postgresql%{pgmajorversion}-contrib
Suggests:       rsync

%description
Every node of an mgrepl cluster accepts reads and writes, and all nodes hold
the same data. A commit is acknowledged when it is on the disks of a majority.

This package contains the extension for PostgreSQL %{pgmajorversion}, and mgreplctl.

%package -n %{sname}-arbitrator
Summary:        Voting member without data for an mgrepl cluster

%description -n %{sname}-arbitrator
The arbitrator lets a cluster of two PostgreSQL nodes keep its quorum when one
of them fails. It does not need PostgreSQL.

%prep
%setup -q -n %{sname}-%{version}

%build
%make_build %{settings} all build/mgreplctl.1

%install
make %{settings} DESTDIR=%{buildroot} PREFIX=%{pginstdir} install install-docs
make %{settings} DESTDIR=%{buildroot} PREFIX=%{_prefix} install-arbitrator
rm %{buildroot}%{pginstdir}/bin/%{sname}-arbitrator
install -D -m 644 README.md %{buildroot}%{pginstdir}/doc/extension/README-%{sname}.md
install -d %{buildroot}%{_datadir}/bash-completion/completions

# A major upgrade needs the packages for two versions.  The links lead to the later one.
%post
update-alternatives --install %{_bindir}/mgreplctl mgreplctl \
    %{pginstdir}/bin/mgreplctl %{pgmajorversion}0 \
    --slave %{_mandir}/man1/mgreplctl.1 mgreplctl-man %{pginstdir}/share/man/man1/mgreplctl.1 \
    --slave %{_datadir}/%{completion} mgreplctl-completion %{pginstdir}/share/%{completion}

%postun
if [ "$1" -eq 0 ]; then
    update-alternatives --remove mgreplctl %{pginstdir}/bin/mgreplctl
fi

%post -n %{sname}-arbitrator
%{?systemd_post:%systemd_post %{sname}-arbitrator.service}

%preun -n %{sname}-arbitrator
%{?systemd_preun:%systemd_preun %{sname}-arbitrator.service}

%files
%license LICENSE
%doc CHANGELOG.md README.md docs
%doc %{pginstdir}/doc/extension/README-%{sname}.md
%{pginstdir}/bin/mgreplctl
%{pginstdir}/bin/%{sname}-*
%{pginstdir}/lib/%{sname}.so
%{pginstdir}/share/bash-completion
%{pginstdir}/share/extension/%{sname}--*.sql
%{pginstdir}/share/extension/%{sname}.control
%{pginstdir}/share/man/man1/mgreplctl.1
%dir %{_datadir}/bash-completion
%dir %{_datadir}/bash-completion/completions

%files -n %{sname}-arbitrator
%license LICENSE
%doc %{_datadir}/doc/%{sname}
%{_bindir}/%{sname}-arbitrator
%{_prefix}/lib/systemd/system/%{sname}-arbitrator.service

%changelog
* Sat Jan 09 2027 The mgrepl developers <mgrepl@example.org> - 2.0-1
- New upstream version; see CHANGELOG.md.

* Tue Jan 05 2027 The mgrepl developers <mgrepl@example.org> - 1.7-1
- New upstream version; see CHANGELOG.md.

* Sun Jan 03 2027 The mgrepl developers <mgrepl@example.org> - 1.6-1
- New upstream version; see CHANGELOG.md.

* Fri Jan 01 2027 The mgrepl developers <mgrepl@example.org> - 1.5-1
- First RPM packages; see CHANGELOG.md.
