#!/bin/sh
# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0
#
# Makes key stores and trust stores in the working directory, which has the brokers' authority in ca.pem and ca.key.
set -eu
keytool() { command keytool -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -noprompt "$@"; }
new() {
	name=$1
	shift
	openssl req -x509 -noenc -days 2 -subj "/CN=$name" -keyout "$name.key" -out "$name.pem" "$@"
}
ec() { new "$@" -newkey ec -pkeyopt ec_paramgen_curve:P-256; }
p12() {
	name=$1 file=$2
	shift 2
	openssl pkcs12 -export -in "$name.pem" -inkey "$name.key" -name "$name" -passout pass:changeit -out "$file" "$@"
}
copy() {
	from=$1 to=$2 type=$3
	shift 3
	keytool -importkeystore -srckeystore "$from.p12" -srcstorepass changeit -destkeystore "$to" -deststoretype "$type" -deststorepass changeit "$@"
}
trust() {
	to=$1
	shift
	keytool -importcert -alias ca -file ca.pem -storepass changeit -keystore "$to" "$@"
}

ec foreign
ec negative -set_serial -5
ec middle -CA ca.pem -CAkey ca.key
ec api -CA foreign.pem -CAkey foreign.key
ec consumer -CA ca.pem -CAkey ca.key
ec producer -CA middle.pem -CAkey middle.key
new rsa -newkey rsa:2048 -CA ca.pem -CAkey ca.key
new pss -newkey rsa-pss -CA ca.pem -CAkey ca.key
new ed25519 -newkey ed25519 -CA ca.pem -CAkey ca.key

p12 api api.p12 -certfile foreign.pem
p12 consumer consumer.p12 -certfile ca.pem
p12 producer producer.p12 -certfile middle.pem
p12 rsa rsa.p12
p12 pss pss.p12
p12 ed25519 ed25519.p12
p12 consumer legacy.p12 -legacy
p12 consumer rc2-128.p12 -legacy -certpbe PBE-SHA1-RC2-128
p12 consumer rc4.p12 -legacy -certpbe PBE-SHA1-RC4-128
p12 consumer sha512.p12 -macalg sha512 -keypbe aes-128-cbc -certpbe aes-128-cbc
p12 consumer no-mac.p12 -nomac
p12 consumer plain-certificates.p12 -certpbe NONE
p12 consumer unencrypted.p12 -certpbe NONE -keypbe NONE
p12 consumer empty-password.p12 -passout pass:
openssl pkcs12 -export -nokeys -in ca.pem -passout pass:changeit -out unmarked.p12

copy consumer consumer.jks jks -srcalias consumer -destkeypass changekey
copy consumer consumer.jceks jceks
copy consumer keytool.p12 pkcs12
copy consumer java8.p12 pkcs12 -J-Dkeystore.pkcs12.legacy
keytool -genseckey -alias secret -keyalg AES -keysize 128 -keystore keytool.p12 -storepass changeit
cp consumer.p12 all.p12
trust all.p12
for type in jks pkcs12; do
	copy producer "two.$type" "$type"
	cp "two.$type" "foreign.$type"
	copy consumer "two.$type" "$type"
	copy api "foreign.$type" "$type"
done
trust trust.p12
trust trust.jks -storetype jks
trust open.p12 -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE -J-Dkeystore.pkcs12.macAlgorithm=NONE
trust plain-trust.p12 -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE
cp trust.jks negative.jks
trust negative.jks -alias negative -file negative.pem
keytool -importkeystore -srckeystore consumer.p12 -srcstorepass changeit -destkeystore umlaut.jks -deststoretype jks -deststorepass:file umlaut

encrypt() {
	file=$1
	shift
	openssl pkcs8 -topk8 -in consumer.key -passout pass:changeit "$@" | cat - consumer.pem >"$file"
}
encrypt 3des.pem -v1 PBE-SHA1-3DES
encrypt md5.pem -v1 PBE-MD5-DES -provider legacy -provider default
encrypt scrypt.pem -scrypt
cat consumer.key consumer.pem >both.pem
cat negative.pem foreign.pem ca.pem >bundle.pem
openssl x509 -in ca.pem -trustout -addtrust serverAuth -out marked.pem
openssl crl2pkcs7 -nocrl -certfile ca.pem -out ca.p7b
mkdir hashed
cp ca.pem foreign.pem hashed
openssl rehash hashed
