// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.security.cert.X509Certificate;
import java.util.List;
import org.apache.kafka.common.security.auth.AuthenticationContext;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SslAuthenticationContext;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** Makes the principal of the first URI name, as brokers with SPIFFE do. Without one, it is the subject. */
public class URIPrincipal extends DefaultKafkaPrincipalBuilder {
    public URIPrincipal() {
        super(null, SslPrincipalMapper.fromRules("DEFAULT"));
    }

    @Override
    public KafkaPrincipal build(AuthenticationContext context) {
        try {
            var leaf = (X509Certificate) ((SslAuthenticationContext) context).session().getPeerCertificates()[0];
            if (leaf.getSubjectAlternativeNames() != null) {
                for (List<?> name : leaf.getSubjectAlternativeNames()) {
                    if (name.get(0).equals(6)) {
                        return new KafkaPrincipal(KafkaPrincipal.USER_TYPE, (String) name.get(1));
                    }
                }
            }
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
        return super.build(context);
    }
}
