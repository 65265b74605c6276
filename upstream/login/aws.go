// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package login

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/aws"
)

// awsCredentialsFile is the one source of AWS credentials that an operator can replace while tiergate runs.
func awsCredentialsFile() string {
	return cmp.Or(os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename())
}

// mskIAM returns AWS_MSK_IAM with the credentials that AWS's own tools would use: those of the
// environment, of the shared files, or of the role of the pod, container or instance. The SDK
// renews those that expire. The others are read again for every authentication, since another
// program may replace them in a file. It is called before a client exists, and reads files only.
func mskIAM() (sasl.Mechanism, error) {
	found, err := config.LoadDefaultConfig(context.Background())
	if err != nil {
		return nil, fmt.Errorf("AWS configuration: %w", err)
	}
	return aws.ManagedStreamingIAM(func(ctx context.Context) (aws.Auth, error) {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		c, err := found.Credentials.Retrieve(ctx)
		if !c.CanExpire {
			current, loadErr := config.LoadDefaultConfig(ctx)
			if loadErr != nil {
				return aws.Auth{}, fmt.Errorf("AWS configuration: %w", loadErr)
			}
			c, err = current.Credentials.Retrieve(ctx)
		}
		if err != nil {
			return aws.Auth{}, fmt.Errorf("no AWS credentials: %w", err)
		}
		return aws.Auth{AccessKey: c.AccessKeyID, SecretKey: c.SecretAccessKey, SessionToken: c.SessionToken, UserAgent: "tiergate"}, nil
	}), nil
}
