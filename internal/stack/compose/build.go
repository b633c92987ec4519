package compose

import (
	"cmp"
	"encoding/csv"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	model "github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
)

// buildPath is the path of a service's build section. The section is validated only when the image is built, so an
// invalid one does not block the deployment of an image from a registry.
const buildPath = "services.*.build"

// Build is a service's build section, translated into the arguments of "docker build".
type Build struct {
	// Context is an absolute path or a URL.
	Context string
	// Flags lack the image's name and the platform.
	Flags []string
	// Stdin is an inline Dockerfile, and Env has the secrets that come from variables.
	Stdin string
	Env   []string
	// Platforms are those that the files ask for, as "linux/arm64".
	Platforms []string
	// Needs has the keys of the services whose images are additional contexts.
	Needs []string
}

// HasBuild reports whether the service with that key has the key build, and whether it also names its image.
func (s *Stack) HasBuild(key string) (hasBuild, isNamed bool) {
	c := s.services[key]
	return c != nil && c.raw["build"] != nil, c != nil && c.Image != ""
}

// ImageOf returns the image of a service of the stack with the given name.
func (s *Stack) ImageOf(stack, key string) string { return s.services[key].image(stack) }

var noImageCharacters = regexp.MustCompile(`[^a-z0-9]+`)

// image returns the service's image. One that is only built is called like the service, as far as an image can be.
func (c *service) image(stack string) string {
	if c.Image != "" || c.raw["build"] == nil {
		return c.Image
	}
	name := strings.ToLower(stack + "_" + c.Name)
	if _, err := reference.WithName(name); err != nil {
		name = strings.Trim(noImageCharacters.ReplaceAllString(name, "-"), "-")
	}
	return name
}

// buildKeys are the keys below build. The cluster keeps no attestations, so provenance and sbom have no effect.
var buildKeys = strings.Fields(`additional_contexts args cache_from cache_to context dockerfile dockerfile_inline
	entitlements extra_hosts isolation labels network no_cache no_cache_filter platforms privileged provenance pull sbom
	secrets shm_size ssh tags target ulimits`)

// Build returns the build of a service for which HasBuild holds. An error is a *FileError.
func (s *Stack) Build(stack, key string) (Build, error) {
	c := *s.services[key]
	raw, in := mapping(c.raw["build"]), new(model.BuildConfig)
	for _, name := range sortedKeys(raw) {
		if strings.HasPrefix(name, "x-") {
			continue
		} else if !slices.Contains(buildKeys, name) {
			c.fail(c.at("build", name), "unknown key; use one of %s", strings.Join(buildKeys, ", "))
		} else if err := decode(map[string]any{name: raw[name]}, in); err != nil {
			c.fail(c.at("build", name), "invalid value: %s", strings.Join(strings.Fields(err.Error()), " "))
		}
	}
	b := Build{Context: cmp.Or(in.Context, s.opts.Dir), Stdin: in.DockerfileInline, Platforms: in.Platforms}
	switch {
	case in.DockerfileInline != "" && in.Dockerfile != "":
		c.fail(c.at("build", "dockerfile_inline"), "conflicts with the key dockerfile: remove one of them")
	case in.DockerfileInline != "":
		b.add("file", "-")
	case filepath.IsAbs(b.Context) && in.Dockerfile != "" && !filepath.IsAbs(in.Dockerfile):
		b.add("file", filepath.Join(b.Context, in.Dockerfile)) // docker would look in the working directory
	default:
		b.add("file", in.Dockerfile)
	}
	for _, name := range sortedKeys(in.Args) {
		if value := in.Args[name]; value != nil {
			b.add("build-arg", name+"="+*value)
		} else if value, ok := s.env[name]; ok {
			b.add("build-arg", name+"="+value)
		}
	}
	b.addOptions(in)
	c.addContexts(&b, stack, in.AdditionalContexts)
	c.addBuildSecrets(&b, in.Secrets)
	return b, c.err
}

// add adds a flag for each value that is not empty. With "=", no value can be taken for a flag.
func (b *Build) add(flag string, values ...string) {
	for _, value := range values {
		if value != "" {
			b.Flags = append(b.Flags, "--"+flag+"="+value)
		}
	}
}

func (b *Build) addOptions(in *model.BuildConfig) {
	b.add("target", in.Target)
	b.add("network", in.Network)
	b.add("isolation", in.Isolation)
	b.add("tag", in.Tags...)
	b.add("cache-from", in.CacheFrom...)
	b.add("cache-to", in.CacheTo...)
	b.add("no-cache-filter", in.NoCacheFilter...)
	b.add("allow", in.Entitlements...)
	b.add("add-host", slices.Sorted(slices.Values(in.ExtraHosts.AsList(":")))...)
	if in.Privileged {
		b.add("allow", "security.insecure")
	}
	if in.NoCache {
		b.add("no-cache", "true")
	}
	if in.Pull {
		b.add("pull", "true")
	}
	if in.ShmSize != 0 {
		b.add("shm-size", strconv.FormatInt(int64(in.ShmSize), 10))
	}
	for _, name := range sortedKeys(in.Labels) {
		b.add("label", name+"="+in.Labels[name])
	}
	for _, name := range sortedKeys(in.Ulimits) {
		u := orZero(in.Ulimits[name])
		b.add("ulimit", fmt.Sprintf("%s=%d:%d", name, cmp.Or(u.Single, u.Soft), cmp.Or(u.Single, u.Hard)))
	}
	keys := each(in.SSH, func(k model.SSHKey) string { return strings.TrimSuffix(k.ID+"="+k.Path, "=") })
	b.add("ssh", slices.Sorted(slices.Values(keys))...)
}

func (c *service) addContexts(b *Build, stack string, contexts model.Mapping) {
	for _, name := range sortedKeys(contexts) {
		context := contexts[name]
		if other, ok := strings.CutPrefix(context, model.ServicePrefix); ok {
			if hasBuild, _ := c.stack.HasBuild(other); !hasBuild {
				c.fail(c.at("build", "additional_contexts"), "%s is not an active service with a build section", other)
				continue
			}
			b.Needs, context = append(b.Needs, other), "docker-image://"+c.stack.ImageOf(stack, other)
		}
		b.add("build-context", name+"="+context)
	}
}

func (c *service) addBuildSecrets(b *Build, secrets []model.ServiceSecretConfig) {
	for _, ref := range secrets {
		fields := []string{"id=" + cmp.Or(ref.Target, ref.Source)}
		if content, ok := c.stack.data("secrets", ref.Source); ok {
			variable := fmt.Sprint("MINISWARM_BUILD_SECRET_", len(b.Env))
			fields, b.Env = append(fields, "env="+variable), append(b.Env, variable+"="+string(content))
		} else if file := orZero(c.stack.files["secrets"][ref.Source]).File; file != "" {
			fields = append(fields, "src="+file)
		} else {
			c.fail(c.at("build", "secrets"), "secret %q must be declared under the top-level key secrets, "+
				"with file or environment", ref.Source)
		}
		var line strings.Builder
		_ = csv.NewWriter(&line).WriteAll([][]string{fields}) // a Builder has no errors
		b.add("secret", strings.TrimSuffix(line.String(), "\n"))
	}
}
