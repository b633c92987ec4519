//go:build !linux

package meter

import "errors"

type socketDiag struct{}

func openSocketDiag(string) (*socketDiag, error)         { return nil, errors.ErrUnsupported }
func (*socketDiag) Close() error                         { return nil }
func (*socketDiag) clients() ([]socketInfo, bool, error) { return nil, false, errors.ErrUnsupported }
